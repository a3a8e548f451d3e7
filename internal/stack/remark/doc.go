// Package remark holds what a plan or a deploy tells the user, besides its changes and its problems.
//
// Code decides by a remark's [Code], [Subject] and [Severity], and never by its words. Only this package reads and
// writes the remarks of a StackPlan or a StackChange. It keeps their documented lists of strings in step, which scripts
// read. wire.go fills both.
//
// # Where a new remark goes
//
//   - What a deploy would do to a service or another object: [Add] in package plan, or in package apply if it arises while
//     the spec is decided. It needs a code in code.go.
//   - The whole stack: [AddToStack] in package plan, with a code.
//   - What happens while a deploy runs: the Warnings of its record, in package deploy. They are stored as text.
//   - A line of a Compose file: warnf in package compose, which records the position. It needs no code.
//   - A build, or the choice of an image: remarks.go in package deployclient, whose Reporter prints it at once.
//
// To reword a warning that is shown only once, list it in wording.go.
package remark
