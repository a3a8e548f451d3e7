// Package audit records what users change, are denied, and run in tasks.
//
// Entries are resources in the store, so they are replicated and backed up with it. A change and its
// entry are one transaction: neither exists without the other. An entry names objects and fields, and
// never holds their values.
//
// Denials have a bound of their own and a rate limit per user, so a flood of them neither displaces a
// change nor keeps the disk busy.
package audit
