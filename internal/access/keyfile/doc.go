// Package keyfile recognizes the key files that swarmctl writes, so that a deploy can keep them out of images and configs.
//
// It judges by content, because users rename and edit these files. It recognizes no other keys: projects and their
// dependencies have many for tests, and refusing those would refuse good deploys.
package keyfile
