// Package clustercmd has the commands cluster, node and takeover. It sets up and upgrades machines over ssh.
package clustercmd
