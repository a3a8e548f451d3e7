// Package composehistory remembers the folders, anonymous volumes, host names and images of the machine's Compose projects.
//
// "docker compose down" removes the only containers that show these, and the first deploy of a project needs them.
// [Folder], [Names] and [Predecessor] are stored in the node's state, so their JSON must stay compatible.
package composehistory
