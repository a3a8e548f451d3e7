// Package shipped validates the configs of a shipped image, and derives its manifests and its reference.
//
// The reference depends only on the configs, so the same content always gets the same one. Layers are stored
// uncompressed, so their digests are the diff IDs of the config: an image cannot claim a layer that an engine
// has cached for another stack without also holding it.
package shipped
