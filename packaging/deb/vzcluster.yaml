name: vzcluster
version: ${VERSION}
version_schema: none
arch: amd64
section: admin
maintainer: ${MAINTAINER}
deb:
  compression: zstd
contents:
  - {src: dist/stage/vzcluster/, dst: /, type: tree}
  - {src: packaging/sysctl/00-vzcluster.conf, dst: /etc/sysctl.d/00-vzcluster.conf, type: config, file_info: {mode: 0644}}
  - {dst: /etc/vzcluster, type: dir}
description: cluster manager for system containers with live migration
depends:
  - vzcluster-cli (= ${VERSION})
  - vzcluster-criu (= ${VERSION})
  - libc6 (>= ${GLIBC})
  - libseccomp2 (>= 2.5)
  - e2fsprogs (>= 1.47)
  - init-system-helpers
  - iproute2
  - nftables
recommends:
  - catatonit
  - dnsmasq-base (>= 2.87)
  - lxcfs
  - restic
scripts:
  postinstall: packaging/deb/postinst.sh
  preremove: packaging/deb/prerm.sh
  postremove: packaging/deb/postrm.sh
