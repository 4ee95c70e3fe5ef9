# The deb and rpm packages. deploy/release runs nfpm in a folder that holds the files of the Linux archive and, in
# doc, its pages. It sets the variables and SOURCE_DATE_EPOCH.
name: trellis
arch: ${PACKAGE_ARCH}
platform: linux
version: ${PACKAGE_VERSION}
release: "1"
section: net
priority: optional
maintainer: The Trellis project
license: Apache-2.0
description: |-
  Message broker that speaks the NATS protocols
  Trellis serves NATS, JetStream, MQTT and WebSocket clients, and accepts the
  configuration files of nats-server. Storage, authentication and message
  transforms are plugins.

contents:
  - {src: trellis, dst: /usr/bin/trellis}
  - {src: systemd/trellis.service, dst: /usr/lib/systemd/system/trellis.service}
  - {src: systemd/trellis.sysusers, dst: /usr/lib/sysusers.d/trellis.conf}
  - {dst: /etc/trellis, type: dir, file_info: {mode: 0755}}
  - src: trellis.conf
    dst: /etc/trellis/trellis.conf
    type: config|noreplace
    file_info: {mode: 0640, owner: root, group: trellis} # it may hold passwords
  - {src: logrotate/trellis, dst: /etc/logrotate.d/trellis, type: config|noreplace}
  - {src: completions/trellis.bash, dst: /usr/share/bash-completion/completions/trellis}
  - {src: completions/trellis.fish, dst: /usr/share/fish/vendor_completions.d/trellis.fish}
  - {src: completions/_trellis, dst: /usr/share/zsh/vendor-completions/_trellis, packager: deb}
  - {src: completions/_trellis, dst: /usr/share/zsh/site-functions/_trellis, packager: rpm}
  # Minimal systems leave out /usr/share/doc, so files that programs read are here too.
  - {dst: /usr/share/trellis, type: dir, file_info: {mode: 0755}}
  - {src: deploy/prometheus, dst: /usr/share/trellis/prometheus, type: tree}
  - {src: deploy/grafana, dst: /usr/share/trellis/grafana, type: tree}
  - {src: systemd/from-nats-server.conf, dst: /usr/share/trellis/from-nats-server.conf}
  - {src: doc, dst: /usr/share/doc/trellis, type: tree}
  - {src: copyright, dst: /usr/share/doc/trellis/copyright, packager: deb}
  - {src: lintian-overrides, dst: /usr/share/lintian/overrides/trellis, packager: deb}
  - {src: THIRD-PARTY-NOTICES, dst: /usr/share/doc/trellis/THIRD-PARTY-NOTICES}

scripts:
  preinstall: scripts/preinstall.sh
  postinstall: scripts/postinstall.sh
  preremove: scripts/preremove.sh
  postremove: scripts/postremove.sh

deb:
  predepends: [passwd]
rpm:
  buildhost: localhost # the default is the host name, which differs between builds
overrides:
  rpm:
    depends: [/usr/sbin/useradd]
