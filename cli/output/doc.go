// Package output prints what swarmctl's commands have to say: tables, lists and summaries, their JSON forms, warnings,
// and the progress of an operation. It contacts no manager.
//
// Data goes to standard output; progress and warnings go to standard error. Tables are meant for people.
// "-o json" is stable: protojson with proto field names, an array for a list and an object for an inspect.
package output
