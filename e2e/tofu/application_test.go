package tofu

import "testing"

// TestApplication changes an application's template, which must not cost it its volume.
func TestApplication(t *testing.T) {
	p := parallelProject(t)
	p.sh(`cp "$TEMPLATES/busybox.tar" layer.tar
image() {
	printf '{"os":"linux","architecture":"amd64","rootfs":{"type":"layers","diff_ids":["sha256:%s"]},"config":%s}' "$(sha256sum <layer.tar | cut -c-64)" \
		'{"Env":["RELEASE='"$1"'"],"Cmd":["sh","-c","echo $RELEASE $WORD >>/data/starts; exec sleep 1d"]}' >config.json
	echo '[{"Config":"config.json","Layers":["layer.tar"]}]' >manifest.json
	tar cf "app-$1.tar" manifest.json config.json layer.tar
}
image 1; image 2`)
	p.write("main.tf", `resource "vzcluster_template" "app" {
  name   = "app-1"
  source = "app-1.tar"
}
resource "vzcluster_container" "app" {
  name        = "app"
  template    = vzcluster_template.app.name
  application = true
  env         = ["WORD=hush"]
  volumes     = { data = { mount_point = "/data", size = "32M" } }
}`)
	p.apply("2 added")
	p.edit(`"app-1"`, `"app-2"`, "app-1.tar", "app-2.tar", "hush", "quiet")
	p.sh("tofu apply -auto-approve | tee out; ! grep 'hush\\|quiet' out", "A container is rebuilt", "1 added, 1 changed, 1 destroyed")
	p.sh("tofu plan -detailed-exitcode; vz exec app -- cat /data/starts", "1 hush 2 quiet")
	p.sh(`vz user add planner --role viewer --file viewer; VZ_CONFIG=$PWD/viewer tofu plan -detailed-exitcode`)

	p.edit("app-2.tar", "app-1.tar") // the same files with another configuration
	p.apply("0 added, 1 changed, 0 destroyed")
}
