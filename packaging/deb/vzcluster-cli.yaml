name: vzcluster-cli
version: ${VERSION}
version_schema: none
arch: amd64
section: admin
maintainer: ${MAINTAINER}
deb:
  compression: zstd
contents:
  - {src: dist/stage/vzcluster-cli/, dst: /, type: tree}
description: command line client of vzcluster
depends:
  - libc6 (>= ${GLIBC})
recommends: [mmdebstrap, lzop, squashfs-tools-ng]
conflicts: [vzctl]
