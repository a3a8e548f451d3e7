// Package state reads and writes the data that Skep adds to SwarmKit's objects: labels on tasks,
// services and other objects, resources of Skep's own kinds, and status messages that are read back.
//
// Docker's managers drop unknown fields, so this data is stored as text. Callers use types and codes,
// and only this package knows the text. Released managers parse the same text during a rolling
// upgrade, so the encodings must not change.
//
// [Labels] and [Kinds] list everything that is stored. A new label or kind needs an entry there.
//
// Only the formats belong here. What a feature decides from its records belongs in that feature's folder.
//
// All functions are pure. A function named Set modifies its argument, which must be a private
// shallow copy; the others leave their arguments unmodified.
package state
