package unpack

import (
	"archive/tar"
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Earlier releases stored such templates as they came. Containers are still made of them, with a warning.
func TestTemplateWithACLsThatCannotBeRead(t *testing.T) {
	needRoot(t)
	file := func(name, key, acl string) ent {
		return ent{Header: tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o660, PAXRecords: map[string]string{key: acl}}}
	}
	raw := archive(t, file("named", "SCHILY.acl.access", "user::rw-\ngroup::---\ngroup:unknown:rw-\nmask::rw-\nother::---\n"),
		file("nfs4", "SCHILY.acl.ace", "owner@:rw::allow"), reg("plain", "x"))
	var omitted Omissions
	root := t.TempDir()
	if err := Unpack(t.Context(), bytes.NewReader(raw), root, Options{IDBase: 1 << 20, IDRange: 1 << 16, Omitted: &omitted}); err != nil {
		t.Fatal(err)
	}
	if text := omitted.String(); !strings.Contains(text, `"/named"`) || !strings.Contains(text, `"/nfs4"`) || strings.Contains(text, "plain") {
		t.Errorf("the warning is %q", text)
	}
	if acl, err := exec.Command("getfacl", "-cnp", root+"/named").Output(); err != nil || !strings.Contains(string(acl), "group::---\ngroup:1114111:rw-") {
		t.Errorf("the rest of the ACL: %s, %v", acl, err)
	}
	if fi, err := os.Stat(root + "/nfs4"); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("without its NFSv4 ACL: %v, %v", fi, err)
	}
	if Unpack(t.Context(), bytes.NewReader(raw), t.TempDir(), Options{}) == nil {
		t.Error("they were left out although nobody is told")
	}
}
