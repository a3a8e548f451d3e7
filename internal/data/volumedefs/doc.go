// Package volumedefs knows which named volumes are defined: they have a driver or driver options.
//
// Such a volume can be a host folder or another machine's share. An engine keeps the definition with
// which it first created a volume, and a later mount by name alone gets that volume. The name therefore
// does not tell whether the deploy role may mount it. There are two sources:
//
//   - [Loop] records every definition in a service or task. A record is never removed, because nothing
//     tells that every engine has removed the volume.
//   - [OnEngines] asks the paired engines, which also know the volumes that were created by hand.
//
// The package also tells whether the mounts of two services can reach the same files (sharing.go). The guard and
// deploys use that to keep deploy users from the data of services with host settings.
package volumedefs
