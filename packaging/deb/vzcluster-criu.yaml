name: vzcluster-criu
version: ${VERSION}
version_schema: none
arch: amd64
section: admin
maintainer: ${MAINTAINER}
license: GPL-2.0-only
depends:
  - libc6 (>= ${CRIU_GLIBC})
  - libnet1
  - libnl-3-200
  - libprotobuf-c1
  - libuuid1
deb:
  compression: zstd
contents:
  - {src: dist/stage/vzcluster-criu/, dst: /, type: tree}
description: CRIU with vzcluster's patches, and its source
