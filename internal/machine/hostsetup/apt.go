package hostsetup

// defineApt defines the shell functions apt_get and apt_install.
//
// A new machine holds apt's locks in its first minutes, and apt itself waits for only some of them. An interrupted
// step leaves dpkg with work to do. The output is kept in a variable, so that a lost connection does not end dpkg.
// A new machine may have no package lists, or outdated ones. Ubuntu's needrestart would restart other services.
const defineApt = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LANGUAGE=
apt_get() {
  for attempt in $(seq 180); do
    said=$(apt-get -qq "$@" 2>&1) && return
    case $said in
      *"dpkg was interrupted"*) said=$(dpkg --configure -a 2>&1) && continue ;;
    esac
    case $said in *"Could not get lock"* | *"locked by another process"*) ;; *) return 1 ;; esac
    test "$attempt" != 1 || echo "apt is in use; waiting for up to 15 minutes" >&2
    sleep 5
  done
  echo "$said" >&2; exit 1
}
apt_install() {
  set -- --no-install-recommends --no-remove install "$@"
  apt_get "$@" || { apt_get update || true; apt_get "$@"; } || { echo "$said" >&2; exit 1; }
}
`

// receivePackage stores its input as $dir/skep.deb, and checks it. /tmp may be a small file system in memory.
const receivePackage = `dir=$(mktemp -d -p /var/tmp); trap 'rm -r "$dir"' EXIT; chmod 755 "$dir"
cat >"$dir/skep.deb"; chmod 644 "$dir/skep.deb"
found=$(dpkg-deb --show --showformat '${Package} for ${Architecture}' "$dir/skep.deb") wanted="skep for $(dpkg --print-architecture)"
test "$found" = "$wanted" || { echo "the package is $found, not $wanted" >&2; exit 1; }
dpkg-deb --fsys-tarfile "$dir/skep.deb" >/dev/null
`

// installPackage also replaces another build of the same version, which apt may take for a downgrade.
const installPackage = defineApt + `apt_install --reinstall --allow-downgrades "$dir/skep.deb"`

// installSkep comes first, so that a wrong package changes nothing.
func installSkep(file string) Step {
	return Step{Title: "Install " + file, InputFile: file, Script: receivePackage + installPackage}
}

// installDocker replaces no engine that is there. Since Debian 13 the docker command is a package of its own.
func installDocker() Step {
	return Step{Title: "Install and start Docker", StartsEngine: true, Script: defineApt + `if ! command -v dockerd >/dev/null; then
  apt_get update || echo "$said" >&2
  version=$(apt-cache policy docker.io | sed -n 's/^ *Candidate: //p')
  echo "Installing the distribution's package docker.io $version" >&2
  apt_install docker.io apparmor ca-certificates $(apt-cache pkgnames docker-cli | grep -x docker-cli)
fi
systemctl enable --quiet --now docker`}
}

// installNftables may fail, because nothing else needs it, and the health report names a node without it. The
// package does not enable its service, which would flush Docker's rules.
func installNftables() Step {
	return Step{Title: "Install nftables", Script: defineApt +
		`(apt_install nftables) || echo "Without nftables, this machine has no firewall of Skep, and no encryption." >&2`}
}

// installWireGuard may fail too. A single machine has no tunnel, and the swarmd of a further one says what it lacks.
func installWireGuard() Step {
	return Step{Title: "Install wireguard-go, because the kernel lacks WireGuard", Script: defineApt +
		`(apt_install wireguard-go) || echo "Without wireguard-go, this machine cannot encrypt its traffic to others." >&2`}
}
