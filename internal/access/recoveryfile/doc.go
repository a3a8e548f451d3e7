// Package recoveryfile reads and writes the file that opens a backup repository after every machine is lost.
//
// It has one NAME='value' per line, so a shell can read it and run restic by hand. The same syntax, without the
// names that begin with SKEP_, serves for the credentials that 'swarmctl backup init --env-file' takes. The
// recovery file is a stored format. Errors never include a value.
package recoveryfile
