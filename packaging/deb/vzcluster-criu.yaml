name: vzcluster-criu
version: ${VERSION}
version_schema: none
arch: amd64
section: admin
maintainer: ${MAINTAINER}
deb:
  compression: zstd
contents:
  - {src: dist/stage/vzcluster-criu/, dst: /, type: tree}
description: the CRIU build that vzcluster is tested with, and its preload library
