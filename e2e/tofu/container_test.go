package tofu

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestVolumes(t *testing.T) {
	p := parallelProject(t)
	const logs = `logs = { mount_point = "/logs", size = "32M", layout = "dir", backup = false }`
	p.write("main.tf", `resource "vzcluster_container" "db" {
  name     = "db"
  template = "busybox"
  started  = true
  layout   = "image"
  disk     = "128M"

  disk_inodes = 5000

  volumes = {
    data = { mount_point = "/data", size = "64M" }
    # more
  }
}`)
	p.apply()
	sameBoot := p.unrestarted("db")
	p.edit("# more", logs)
	p.apply("1 changed")
	p.edit(`"32M"`, `"48M"`)
	p.apply("1 changed")
	if v, _ := p.container("db").Spec.Volume("logs"); v.Bytes != 48<<20 || !v.NoBackup {
		t.Errorf("the volume is %+v", v)
	}
	p.sh("vz exec db -- sh -c 'grep /logs /proc/mounts && echo precious >/logs/file'")

	p.edit("logs = {", "# logs = {")
	p.planFails("", "only a stopped container can detach it", "started = false", "keeps the volume logs")
	sameBoot()
	p.edit("started  = true", "started  = false")
	p.apply("1 changed")
	p.sh("vz set db --diskinodes 10000; tofu plan -detailed-exitcode") // as when its image has grown
	p.sh("tofu state show vzcluster_container.db", `detached_volumes = [ "logs", ]`)
	p.edit("# logs = {", "logs = {", "started  = false", "started  = true")
	p.apply("1 changed")
	p.sh("vz exec db -- cat /logs/file", "precious")

	p.edit(`layout = "dir"`, `layout = "image"`, "started  = true", "started  = false")
	p.planFails("", "are fixed", "tofu destroy -refresh=false")
	p.sh("vz exec db -- cat /logs/file", "precious")
	p.sh("tofu destroy -refresh=false -auto-approve", "1 destroyed")
}

func TestFailures(t *testing.T) {
	p := parallelProject(t)
	p.write("main.tf", `resource "vzcluster_container" "x" {
  name     = "x"
  template = "missing"
  memory   = "64"
  init     = ["/missing"]
  protect  = true
}`)
	p.sh("! tofu plan", "memory: it has no unit")
	p.edit(`"64"`, `"64M"`)
	p.applyFails(`template "missing": unknown`)
	p.edit(`"missing"`, `"busybox"`)
	p.applyFails("was not started")
	p.edit(`["/missing"]`, `[]`)
	p.apply("is tainted", "1 added, 0 changed, 1 destroyed")
	p.sh("! tofu destroy -auto-approve", "it is protected")

	t.Log("a full node is not waited for")
	var n cluster.Node
	if err := c.JSON(t.Context(), &n, "node", "show", p.container("x").Node); err != nil {
		t.Fatal(err)
	}
	all := fmt.Sprintf(`"%dM"`, n.Info.Capacity.MemoryBytes>>20) // more would fail the plan
	p.sh("vz create neighbour --ostemplate busybox --ram 64M --start --on " + n.Name)
	p.edit(`"64M"`, all)
	p.applyFails("Cannot update the container")
	p.sh("vz destroy neighbour --force; tofu state show vzcluster_container.x", `memory = "64M"`)

	t.Log("another container with the CTID is left alone, also by a saved plan")
	p.edit(all, `"64M"`)
	p.sh("vz set x --protect no; tofu plan -destroy -out saved; vz destroy x --force; vz create " + p.container("x").CTID + " --name x --ostemplate busybox; tofu apply saved")
	p.applyFails("Cannot create the container")
	p.sh("tofu destroy -auto-approve; vz destroy x")
}

// TestUnknownValues takes values from a resource that changes in the same apply.
func TestUnknownValues(t *testing.T) {
	p := parallelProject(t)
	p.write("main.tf", `resource "terraform_data" "in" { input = { size = "64M", address = "10.77.1.90", network = "default" } }
resource "vzcluster_container" "late" {
  name      = "late"
  template  = "busybox"
  memory    = terraform_data.in.output.size
  network   = terraform_data.in.output.network
  addresses = [terraform_data.in.output.address]
  volumes   = { data = { mount_point = "/data", size = terraform_data.in.output.size } }
}`)
	p.apply()
	sameBoot := p.unrestarted("late")
	p.edit(`"64M"`, `"65536K"`)
	p.apply("0 destroyed")
	p.edit(`"65536K"`, `"96M"`, "10.77.1.90", "10.77.1.91")
	p.apply("2 changed")
	p.sh("vz exec late -- ip address", "10.77.1.91/16")
	sameBoot()
}

func TestLockedContainer(t *testing.T) {
	p := parallelProject(t)
	p.write("main.tf", `provider "vzcluster" { operation_timeout = "5m" }
resource "vzcluster_container" "busy" {
  name     = "busy"
  template = "busybox"
  memory   = "128M"
}`)
	p.apply()
	p.sh("vz exec busy -- dd if=/dev/urandom of=/ballast bs=1M count=64")
	// A backup that nobody reads holds the lock.
	env, err := c.Lab.Environ()
	p.must(err)
	backup := exec.CommandContext(t.Context(), c.Program(), "backup", "busy", "--output", "-")
	backup.Env = slices.Concat(os.Environ(), env)
	archive, err := backup.StdoutPipe()
	p.must(err)
	p.must(backup.Start())
	_, err = io.CopyN(io.Discard, archive, 1)
	p.must(err)

	p.edit(`"5m"`, `"1s"`, `"128M"`, `"160M"`)
	p.applyFails("operation_timeout has passed", "is under way")
	p.edit(`"1s"`, `"5m"`)
	p.sh("mkfifo refused")
	released := make(chan error, 1)
	go func() {
		_, _ = p.try("cat refused") // returns when the apply is waiting
		_, _ = io.Copy(io.Discard, archive)
		released <- backup.Wait()
	}()
	p.sh(`TF_LOG_PROVIDER=info tofu apply -auto-approve 2>&1 | tee >(grep -m1 'waiting for' >seen; echo >refused; cat >/dev/null); cat seen`, "1 changed", "waiting for")
	p.must(<-released)
}
