// Package imagehistory remembers which images have run on the machine's volumes and folders, and describes how a registry
// can supply them. [Uses] is stored in the node's state, so its JSON must stay compatible.
package imagehistory
