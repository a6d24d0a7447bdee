# The Debian package. dist.sh sets the variables.
name: delay-scheduler
arch: ${DEB_ARCH}
version: ${DEB_VERSION}
version_schema: none
section: net
priority: optional
maintainer: ${DEB_MAINTAINER}
license: Apache-2.0
description: |-
  Delayed delivery, retries and dead-letter management for Apache Kafka
  Forwards each record of a delay or retry topic to its target when it is due.
depends: [init-system-helpers, passwd]
umask: 0o022

contents:
  - {src: "${STAGE}/scheduler", dst: /usr/bin/scheduler, expand: true, file_info: {mode: 0o755}}
  - {src: "${STAGE}/doc", dst: /usr/share/doc/delay-scheduler, expand: true, type: tree}
  - {src: LICENSE, dst: /usr/share/doc/delay-scheduler/copyright, file_info: {mode: 0o644}}
  - {src: deploy/systemd/delay-scheduler.service, dst: /usr/lib/systemd/system/delay-scheduler.service, file_info: {mode: 0o644}}
  - {src: deploy/systemd/scheduler.yaml, dst: /etc/delay-scheduler/scheduler.yaml, type: config|noreplace, file_info: {mode: 0o644}}

scripts:
  postinstall: deploy/package/postinst
  preremove: deploy/package/prerm
  postremove: deploy/package/postrm
