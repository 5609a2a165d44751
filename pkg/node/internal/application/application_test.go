package application

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A template's outline must give the answers that its files give.
func TestTemplateAndRootAgree(t *testing.T) {
	dir := t.TempDir()
	pack := exec.Command("sh", "-ec", `mkdir -p root/usr/bin root/etc root/srv root/accounts; cd root
		printf x >usr/bin/serve; chmod +x usr/bin/serve; ln usr/bin/serve srv/run; printf x >usr/bin/text
		ln -s usr/bin bin; ln -s /usr/bin/serve usr/bin/absolute; ln -s ../../../../../../../../bin/sh usr/bin/outside; ln -s loop usr/bin/loop
		printf 'app:x:1000:1001::/:/bin/sh\nbig:x:70000:1::/:/bin/sh\n' >accounts/passwd; ln -s ../accounts/passwd etc/passwd
		printf 'staff:x:50:app\nfar:x:70000:app\n' >etc/group
		tar czf ../template.tar .`)
	pack.Dir = dir
	if out, err := pack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	words := strings.Fields
	for _, c := range []struct {
		spec cluster.Spec
		want string
	}{
		{cluster.Spec{Command: words("serve -v")}, "[/.vzcluster-init -- serve -v] 0:0 []"},
		{cluster.Spec{Command: words("/bin/absolute"), User: "app"}, "1000:1001 [50]"},
		{cluster.Spec{Command: words("./run"), WorkDir: "/srv", User: "7:staff"}, "7:50 []"},
		{cluster.Spec{Init: words("/srv/run")}, "[/srv/run] 0:0"},
		{cluster.Spec{Command: words("/data/tool"), Volumes: []cluster.Volume{{Name: "d", MountPoint: "/data"}}}, "0:0"},
		{cluster.Spec{}, "neither an entrypoint nor a command"},
		{cluster.Spec{Command: words("run")}, "is missing in the image or not executable; correct the image or --command"},
		{cluster.Spec{Entrypoint: words("run"), Command: words("serve")}, "correct the image or --entrypoint"},
		{cluster.Spec{Init: words("run")}, "correct the image or --init"},
		{cluster.Spec{Command: words("serve"), Env: words("PATH=/srv")}, "is missing"},
		{cluster.Spec{Command: words("text")}, "is missing"},
		{cluster.Spec{Command: words("/srv")}, "is missing"},
		{cluster.Spec{Command: words("outside")}, "is missing"},
		{cluster.Spec{Command: words("loop")}, "is missing"},
		{cluster.Spec{Command: words("serve"), User: "ghost"}, "is not in the image"},
		{cluster.Spec{Command: words("serve"), User: "big"}, "an ID above 65535"},
		{cluster.Spec{Command: words("serve"), WorkDir: "/bin/serve"}, "is a file"},
	} {
		p, err := Find(c.spec, dir+"/root")
		got := fmt.Sprintf("%v %d:%d %v", p.Args, p.UID, p.GID, p.Groups)
		if err != nil {
			got = err.Error()
		}
		early, unknown := CheckTemplate(t.Context(), cluster.Container{Spec: c.spec}, dir+"/template.tar")
		if !strings.Contains(got, c.want) || unknown != nil || fmt.Sprint(early) != fmt.Sprint(err) {
			t.Errorf("%v: the root gives %s, want %s; the template %v, %v", c.spec.Command, got, c.want, early, unknown)
		}
	}

	if err := os.WriteFile(dir+"/root"+configFile, []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Find(cluster.Spec{Command: words("serve")}, dir+"/root"); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("with a damaged configuration: %v", err)
	}
}

func TestTemplateThatIsNotFoundOut(t *testing.T) {
	for name, script := range map[string]string{
		"long links":     `for i in 0 1 2 3; do ln -s l$((i+1))$(printf '/a%.0s' $(seq 2000)) l$i; done`,
		"large accounts": `mkdir etc; truncate -s 2M etc/passwd`,
	} {
		dir := t.TempDir()
		pack := exec.Command("sh", "-ec", "mkdir root; cd root; "+script+"; tar cf ../template.tar .")
		pack.Dir = dir
		if out, err := pack.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		c := cluster.Container{Spec: cluster.Spec{Command: []string{"/l0/x"}}}
		if refusal, err := CheckTemplate(t.Context(), c, dir+"/template.tar"); refusal != nil || err == nil {
			t.Errorf("%s: %v, %v", name, refusal, err)
		}
	}
}
