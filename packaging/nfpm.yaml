# packaging/dist sets the variables and runs nfpm in the staging directory.
name: skep
arch: ${ARCH}
version: ${VERSION}
section: admin
maintainer: Skep maintainers
license: Apache-2.0
description: |
  Swarm manager compatible with Docker Swarm
  Skep schedules containers and native processes on a cluster of machines.
recommends:
  - openssh-client
suggests:
  - docker.io | docker-ce
contents:
  - {src: bin/*, dst: /usr/bin/}
  - {src: libexec/skep/restic, dst: /usr/libexec/skep/restic}
  - {src: lib/systemd/system/swarmd*, dst: /usr/lib/systemd/system/}
  - {src: lib/systemd/system/docker.service.d/skep.conf, dst: /usr/lib/systemd/system/docker.service.d/skep.conf}
  - {src: share/bash-completion/completions/*, dst: /usr/share/bash-completion/completions/}
  - {src: share/fish/vendor_completions.d/*, dst: /usr/share/fish/vendor_completions.d/}
  - {src: share/zsh/site-functions/*, dst: /usr/share/zsh/vendor-completions/}
  - {src: share/skep/alerts.yml, dst: /usr/share/skep/alerts.yml}
  - {src: share/doc/skep/LICENSE, dst: /usr/share/doc/skep/copyright}
  - {src: share/doc/skep/LICENSE.restic, dst: /usr/share/doc/skep/LICENSE.restic}
  - {src: share/doc/skep/swarmd.env, dst: /usr/share/skep/swarmd.env}
  # As a conffile, it could stop an upgrade with a question.
  - {src: share/doc/skep/needrestart.conf, dst: /etc/needrestart/conf.d/skep.conf}
scripts:
  preinstall: ../debian/preinst
  postinstall: ../debian/postinst
  preremove: ../debian/prerm
  postremove: ../debian/postrm
