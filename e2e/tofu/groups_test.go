package tofu

import "testing"

func TestSecurityGroups(t *testing.T) {
	p := parallelProject(t)
	p.write("main.tf", `resource "vzcluster_security_group" "front" {
  name  = "front"
  rules = ["IN tcp 443, 80 from any"]
}
resource "vzcluster_security_group" "store" {
  name        = "store"
  description = "only for the front"
  rules       = ["in tcp 5432 from ${vzcluster_security_group.front.id}", "out none"]
}
resource "vzcluster_container" "store" {
  name            = "store"
  template        = "busybox"
  security_groups = [vzcluster_security_group.store.name]
}`)
	p.apply("3 added")
	p.sh("vz security-group show store", "in tcp 5432 from front", "out none", "(store)")
	p.reimport("security_group.front", "front", "security_group.store", "store", "container.store", "store")

	t.Log("a change and drift")
	p.edit("5432", "5433")
	p.sh("vz security-group set front --rule 'in icmp'")
	p.apply("0 added, 2 changed")
	p.sh("vz security-group list -j | jq -c '[.[].rules | sort]'", `[["in tcp 80,443"],["in tcp 5433 from front","out none"]]`)
	p.edit("5433", "70000")
	p.planFails("", "not a port")
	p.edit("70000", "5433")
	p.sh("tofu destroy -auto-approve", "3 destroyed")
}
