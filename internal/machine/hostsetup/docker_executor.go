package hostsetup

// DockerExecutorRemoved tells the owner of a node with --executor docker what to do before the upgrade.
// packaging/debian/preinst prints the same text.
const DockerExecutorRemoved = `--executor docker has been removed. Take these steps while the node runs Skep 0.13.0 or earlier:
  1. Stop the node's tasks: swarmctl node drain --force NODE
     Wait until 'docker ps' on the node lists none of them.
  2. In swarmd's flags (/etc/default/swarmd), replace --executor docker with --engine /var/run/docker.sock
     A worker also needs SWARM_JOIN_TOKEN there, from: swarmctl cluster join-token -q worker
  3. Restart swarmd: systemctl restart swarmd
  4. Let the node run tasks again: swarmctl node activate NODE
Then upgrade.`
