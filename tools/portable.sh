# Commands that differ between GNU and macOS, for the scripts of 'make package'. Those must also run in bash 3.2.

sha256() {
  if command -v sha256sum >/dev/null; then sha256sum "$@"; else shasum -a 256 "$@"; fi
}

# set_times DIR SECONDS gives everything in DIR a time since the epoch.
set_times() {
  local format=+%Y%m%d%H%M.%S stamp
  stamp=$(date -u -d "@$2" "$format" 2>/dev/null) || stamp=$(date -u -r "$2" "$format")
  TZ=UTC0 find "$1" -exec touch -t "$stamp" {} +
}
