// Package shippedclient builds images with the user's Docker, and uploads the layers that a swarm lacks.
//
// It runs the docker program, so it follows the user's context and works with an engine in a virtual machine. Layers
// come from a push to a registry in this process, or from 'docker save' if the engine cannot reach that. The
// config of a shipped image is derived from 'docker image inspect' and has no times, history or labels of Compose,
// so an unchanged image keeps its reference in both image stores.
package shippedclient
