// Package project has no code. Its subpackages read a Compose project, and make its services behave as they do under Compose.
// Planning and deploying are in folder stack, and volumes and folders in folder data.
//
//   - compose translates the files into specs, and checkout asks git about them.
//   - placement decides on which machine a single service runs.
//   - hostsettings gives a container the settings that a swarm service cannot have, such as devices.
//   - keptfiles lets a replica keep the files outside its volumes.
//   - filecopy copies files into and out of a service, as "docker compose cp" does.
//   - reservednames keeps "docker compose up" from starting a second writer on a service's data.
//   - ownnames lets a replica resolve its own names from its start.
//
// The table in compose/networkchoice.go decides whether a project's network is an overlay or a local network. A local network
// is no object of the swarm. Each service stores its definition with its host settings, and hostsettingsnode creates it.
// stack/apply/localnetworks.go pins the service to the node that has the network's other containers.
package project
