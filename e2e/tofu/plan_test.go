package tofu

import "testing"

// TestPlanOfRemovals: what the cluster would refuse to destroy keeps all that depends on it.
func TestPlanOfRemovals(t *testing.T) {
	p := parallelProject(t)
	p.write("main.tf", `resource "vzcluster_network" "kept" {
  name    = "kept"
  driver  = "vxlan"
  subnets = [{ cidr = "10.64.0.0/24" }]
}
resource "vzcluster_container" "kept" {
  name       = "kept"
  template   = "busybox"
  network    = vzcluster_network.kept.name
  addresses  = ["10.64.0.5"]
  privileged = false
  started    = false
  protect    = true
  # more
}
resource "vzcluster_backup_schedule" "kept" {
  container_id = vzcluster_container.kept.id
  repository   = "offsite"
}`)
	p.planIsQuiet()
	p.apply("3 added")
	p.planFails("-destroy", "it is protected")
	p.planFails("-replace vzcluster_container.kept", "it is protected")
	p.planFails("-replace vzcluster_network.kept", "stays in the network kept")
	p.edit("privileged = false", "privileged = true")
	p.applyFails("it is protected")
	p.edit("privileged = true", "privileged = false")
	p.sh("tofu plan -detailed-exitcode; mv main.tf away")
	p.planFails("", "it is protected")
	p.sh("mv away main.tf; tofu taint vzcluster_container.kept")
	p.planFails("", "is protected")
	p.sh("tofu untaint vzcluster_container.kept")
	p.write("more.tf", `resource "vzcluster_container" "more" {
  name       = "more"
  template   = "busybox"
  network    = "kept"
  addresses  = ["10.64.0.5"]
  depends_on = [vzcluster_container.kept]
}`)
	p.planFails("", "is protected")
	p.edit("10.64.0.5", "10.64.0.6")
	p.sh("tofu plan; rm more.tf", "The apply may fail")
	p.edit("10.64.0.6", "10.64.0.5")

	p.edit("protect    = true", "protect    = false")
	p.apply("1 changed")
	p.edit("privileged = false", "privileged = true")
	p.planIsQuiet() // its own name and address are not in the way
	p.edit("privileged = true", "privileged = false", `"busybox"`, `"missing"`)
	p.planFails("", `template "missing": unknown`)

	t.Log("a template of the same plan hides no refusal")
	p.sh(`cp "$TEMPLATES/busybox.tar" next.tar`)
	p.write("next.tf", `resource "vzcluster_template" "next" {
  name   = "next"
  source = "next.tar"
}`)
	p.edit(`"missing"`, "vzcluster_template.next.name")
	p.planIsQuiet()
	p.edit("# more", `memory = "4T"`)
	p.planFails("", "No node is that large")
	p.edit(`memory = "4T"`, "description = uuid()")
	p.sh("tofu plan; rm next.tf", "The replacement was not checked")
	p.edit("description = uuid()", "# more", "vzcluster_template.next.name", `"missing"`)

	t.Log("a network is replaced together with its containers")
	p.edit(`"missing"`, `"busybox"`, "10.64.0.0", "10.65.0.0", "10.64.0.5", "10.65.0.5", "# more", "lifecycle { replace_triggered_by = [vzcluster_network.kept] }")
	p.apply("network kept has 1 container", "3 added, 0 changed, 3 destroyed")
}

func TestPlanOfChanges(t *testing.T) {
	p := parallelProject(t)
	p.write("main.tf", `resource "vzcluster_container" "old" {
  name         = "asked"
  template     = "busybox"
  started      = false
  initial_node = "n9"
  # more
}`)
	p.planFails("", `node "n9": unknown`)
	p.edit(`initial_node = "n9"`, `constraints = ["rack=none"]`)
	p.planFails("", "no node can take it")
	p.edit(`constraints = ["rack=none"]`, `memory = "4T"`)
	p.planFails("", "No node is that large")
	p.edit(`memory = "4T"`, `description = "first"`)
	p.apply()

	p.edit(`"first"`, `"second"`)
	if p.planIsQuiet(); p.container("asked").Spec.Description != "first" {
		t.Error("the plan has made the change")
	}
	p.sh("vz user add reader --role viewer; export VZ_CONFIG=$PWD/reader.context.json; tofu plan", "This identity cannot apply the plan")
	p.edit("# more", `user_data = "#cloud-config\nusers:\n\t- a"`)
	p.planFails("", "cannot read it as YAML")
	p.planFails("-destroy", "tofu destroy -refresh=false")
	p.sh("tofu plan -destroy -refresh=false", "1 to destroy")

	t.Log("the same plan may free a name")
	p.edit("user_data", "# user_data", `"old"`, `"new"`)
	p.sh("tofu plan", "The apply may fail", "1 to add, 0 to change, 1 to destroy")
}
