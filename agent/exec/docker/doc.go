// Package docker runs tasks as containers on the local Docker Engine. It requires
// Linux and API 1.40 (Docker 19.03) or newer. The engine is not a member of the
// swarm, and may be a member of a different one.
//
// # Containers
//
// Prepare pulls the image and creates the container, with the name (SERVICE.SLOT.ID)
// and com.docker.swarm labels that Docker Swarm uses. All task state is read from the
// engine, so a restarted agent finds the container by name. On startup the agent
// removes this node's containers that belong to no known task.
//
// Containers have no restart policy, because restarts are up to the managers. While
// the engine is unreachable, operations return temporary errors and are retried.
// Engine events only trigger a new inspection; their content is ignored.
//
// # Images
//
// Images are pulled for every task, with the credentials in its spec, unless they are
// given by ID, or by digest and present. If the pull fails, a local image is used.
// Without one the task is REJECTED with the pull error.
//
// Before each pull the executor removes images that it pulled earlier and that have
// been unused for a day. It never removes other images.
//
// # Secrets and configs
//
// An engine outside a swarm has no secrets API. The executor writes each file, with
// the owner and mode from the spec, to a private tmpfs directory and bind-mounts it
// read-only at /run/secrets/NAME (configs: /NAME) or at its absolute target. The files
// are deleted when the task exits. A node without a tmpfs rejects such tasks.
//
// The engine must see that directory at the same path, so a containerized swarmd needs
// it mounted from the host. Setting owners requires root. Owners are host IDs and are
// not adjusted for userns-remap.
//
// # Networks
//
// A container uses the default bridge, or the "host" or "bridge" network if its
// service names one. Host-mode ports work like `docker run --publish`. Other networks
// and ingress ports are unsupported: the node advertises no driver for them, and
// rejects such a task if it receives one.
//
// # Other differences from an engine in swarm mode
//
// Every spec field that the engine API can express is applied, including swap limits
// and logs of TTY containers. Mount options that an older engine would silently ignore
// are rejected. Cluster volumes are bind-mounted from the agent's mount path. A log
// tail counts the lines of both streams.
package docker
