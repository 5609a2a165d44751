terraform {
  required_providers {
    vzcluster = { source = "vzcluster.invalid/vzcluster/vzcluster" }
  }
}

resource "vzcluster_template" "base" {
  name   = "base"
  source = "busybox.tar"
}

resource "vzcluster_network" "back" {
  name          = "back"
  driver        = "vxlan"
  subnets       = [{ cidr = "10.50.0.0/24" }]
  nat           = true
  nat_addresses = ["10.77.0.200"]
}

resource "vzcluster_container" "web" {
  name      = "web"
  template  = vzcluster_template.base.name
  cpus      = 0.05
  memory    = "64M"
  network   = vzcluster_network.back.name
  addresses = ["auto"]
  tags      = ["web"]

  volumes = {
    data = { mount_point = "/data", size = "32M" }
  }
}

resource "vzcluster_forward" "http" {
  network      = vzcluster_network.back.name
  port         = 80
  container_id = vzcluster_container.web.id
}

resource "vzcluster_backup_schedule" "web" {
  container_id = vzcluster_container.web.id
  repository   = "offsite"
  schedule     = "30 2 29 2 *"
  keep_daily   = 7
}
