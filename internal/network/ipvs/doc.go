// Package ipvs says what follows if a node lacks IPVS, the kernel's load balancer, as an unprivileged LXC container does.
// Docker then only logs an error. Its containers reach no virtual IP, and its ingress ports stay closed.
//
// A swarmd reports the lack in its node's description. A node that reports nothing counts as having IPVS. So does one
// whose engine has the nftables backend, which balances without it.
package ipvs
