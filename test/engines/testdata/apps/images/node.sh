# Node with npm, and the modules that a project's Dockerfile would install.
# Many machines have a newer nodejs installed than the mirror has, and apt would try to download that version.
apt-get() { command apt-get -o Dir::State::status=/dev/null "$@"; }
packages npm node-sqlite3 node-ws
rm -rf usr/include
instructions 'ENV NPM_CONFIG_UPDATE_NOTIFIER=false' 'CMD ["node"]'
