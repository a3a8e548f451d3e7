package hostsetup

// DockerExecutorRemoved tells the owner of a node with --executor docker what to do before the upgrade.
// packaging/debian/preinst prints the same text.
const DockerExecutorRemoved = `--executor docker has been removed. Take these steps while the node runs Skep 0.13.0 or earlier:
  1. Scale to 0 each service that has a volume on the node, so that it does not start elsewhere without its data.
     This lists them: swarmctl volume claims
  2. Stop the node's other tasks: swarmctl node drain --force NODE
     Wait until 'docker ps' on the node lists none of them.
  3. In swarmd's flags (/etc/default/swarmd), replace --executor docker with --engine /var/run/docker.sock
     Remove --hostname, --generic-node-resources and --gossip on. If you have set DOCKER_HOST, name its socket instead.
     A worker also needs SWARM_JOIN_TOKEN there, from: swarmctl cluster join-token -q worker
  4. Restart swarmd: systemctl restart swarmd
     With autolock, unlock a manager: swarmctl cluster unlock
  5. Let the node run tasks again: swarmctl node activate NODE
  6. The node has a new ID, so correct any constraint on node.id. For each volume of step 1, run:
     swarmctl volume release VOLUME
     Then scale its service up, with a constraint on node.hostname if the swarm has other nodes.
  7. Upgrade again`
