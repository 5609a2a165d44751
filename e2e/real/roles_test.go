package real

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Who lacks the role for a command gets exit code 6 and is told which role it needs; nothing is changed, and the audit log has it. With that role the
// same command works. What is said on a command line that is nobody else's business, such as a join token's secret, is in no master's log.
func TestRoles(t *testing.T) {
	ctx := harness.Context(t, 3*time.Minute)
	c.Run(t, ctx, "create", "roles", "--ostemplate", "busybox", "--on", "n1", "--ram", "32M", "--diskspace", "64M", "--start")
	t.Cleanup(func() { c.Run(t, harness.Context(t, time.Minute), "destroy", "roles", "--force", "--yes") })
	c.Run(t, ctx, "create", "roles-3", "--ostemplate", "busybox", "--ram", "32M", "--diskspace", "64M", "--privileged")
	t.Cleanup(func() { c.Run(t, harness.Context(t, time.Minute), "destroy", "roles-4", "--yes") })
	contexts := map[cluster.Role]string{}
	for _, r := range cluster.Roles() {
		name := "e2e-" + string(r)
		contexts[r] = filepath.Join(t.TempDir(), name)
		c.Run(t, ctx, "user", "add", name, "--role", string(r), "--file", contexts[r])
		t.Cleanup(func() { c.Run(t, harness.Context(t, time.Minute), "user", "remove", name, "--yes") })
	}
	const secret = "correct-horse-battery-staple"
	commands := []struct {
		least cluster.Role
		args  string
	}{
		{cluster.RoleViewer, "status"},
		{cluster.RoleViewer, "list -a"},
		{cluster.RoleViewer, "node list"},
		{cluster.RoleViewer, "show roles"},
		{cluster.RoleOperator, "node cordon n3 --yes"},
		{cluster.RoleOperator, "node uncordon n3 --yes"},
		{cluster.RoleOperator, "exec roles -- echo " + secret},
		{cluster.RoleOperator, "set roles --cpuunits 1234"},
		{cluster.RoleOperator, "migrate roles --to n2"},
		{cluster.RoleOperator, "stop roles --force"},
		{cluster.RoleOperator, "start roles"},
		{cluster.RoleOperator, "create roles-2 --ostemplate busybox --ram 32M --diskspace 64M"},
		{cluster.RoleOperator, "destroy roles-2 --yes"},
		{cluster.RoleAdmin, "destroy roles-3 --yes"},
		{cluster.RoleAdmin, "create roles-4 --ostemplate busybox --ram 32M --diskspace 64M --privileged"},
		{cluster.RoleAdmin, "user role e2e-viewer viewer"},
		{cluster.RoleAdmin, "audit list"},
		{cluster.RoleAdmin, "ha disarm"},
		{cluster.RoleAdmin, "ha arm"},
		{cluster.RoleAdmin, "node token"},
	}
	as := func(r cluster.Role, args string) (stdout, stderr string, code int) {
		res, err := c.CLI(ctx, append([]string{"--config", contexts[r]}, strings.Fields(args)...)...)
		if err != nil {
			t.Fatal(err)
		}
		return res.Stdout, res.Stderr, res.Code
	}
	before := snapshot(t, ctx)
	for _, cmd := range commands {
		for _, r := range cluster.Roles() {
			if r.Includes(cmd.least) {
				continue
			}
			out, line, code := as(r, cmd.args)
			if code != 6 || out != "" || !strings.HasPrefix(line, "error: DENIED: ") || !strings.Contains(line, "needs the role ") {
				t.Errorf("%s as %s: exit %d, %q, %q; want 6 and the role that is missing", cmd.args, r, code, out, line)
			}
		}
	}
	if after := snapshot(t, ctx); after != before {
		t.Errorf("what was refused changed the state:\nbefore %s\nafter  %s", before, after)
	}
	secrets := []string{secret}
	for _, cmd := range commands {
		out, line, code := as(cmd.least, cmd.args)
		if code != 0 {
			t.Errorf("%s as %s: exit %d, %s", cmd.args, cmd.least, code, line)
		}
		if cmd.args == "node token" {
			secrets = append(secrets, out[strings.LastIndexByte(out, '.')+1:len(out)-1])
		}
	}

	var records []audit.Record
	if err := c.JSON(ctx, &records, "audit", "list", "-n", "1000"); err != nil {
		t.Fatal(err)
	}
	events := map[string]bool{}
	for _, r := range records {
		events[r.Caller+" "+string(r.Event)+" "+r.Method[strings.LastIndexByte(r.Method, '/')+1:]] = true
	}
	for _, want := range []string{"user e2e-viewer denied Exec", "user e2e-viewer denied Migrate", "user e2e-operator denied CreateToken",
		"user e2e-operator begin Exec", "user e2e-operator end Exec", "user e2e-admin begin CreateToken", "user e2e-admin end CreateToken"} {
		if !events[want] {
			t.Errorf("the audit log does not have %q", want)
		}
	}
	audits := 0 // a master that has carried nothing out has none
	for _, m := range []string{"m1", "m2", "m3"} {
		audits += search(t, c.Lab.DiskPath(m, "master.audit"), secrets)
		search(t, c.Lab.LogPath(m, lab.RoleMaster), secrets)
	}
	if audits == 0 {
		t.Error("no master has an audit log")
	}
}

// search fails if one of the secrets is in a file of a directory, or in the file itself, and returns how many files there are.
func search(t *testing.T, path string, secrets []string) (files int) {
	t.Helper()
	if err := filepath.WalkDir(path, func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		files++
		b, err := os.ReadFile(p)
		for _, s := range secrets {
			if len(s) < 20 || strings.Contains(string(b), s) {
				t.Errorf("%s has the secret %q", p, s)
			}
		}
		return err
	}); err != nil {
		t.Error(err)
	}
	return files
}
