// Package remark holds what a plan or a deploy tells the user, besides its changes and its problems.
//
// Code decides by a remark's [Code], [Subject] and [Severity], and never by its words. Only this package reads and
// writes the remarks of a StackPlan or a StackChange. It keeps their documented lists of strings in step, which scripts
// read.
package remark
