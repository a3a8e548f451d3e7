// Package plugin locates the plugins on a machine and is the client for CSI drivers.
// A plugin called NAME listens on the Unix socket NAME.sock in the plugin directory,
// or, for a manager, is a managed plugin of the paired Docker Engine; see Finder.
//
// Only the clients for plugins belong in this folder: package secrets is the one for secret
// providers. Packages manager/csi and agent/csi decide which CSI calls to make.
//
// Drivers may misbehave, so calls time out after CallTimeout, responses are limited
// in size, and errors name the driver and the method.
package plugin
