// Package guard applies the rights of the read and deploy roles to gRPC requests. Admins bypass it,
// except that they cannot define a volume which a deploy user would then reach without a grant (volumes.go).
//
// A request passes four steps, on the manager that runs its handler:
//
//  1. The method must have a row in package featuregate that admits the role.
//  2. The stacks and objects that the request names must be the caller's (request.go).
//  3. Every transaction is reviewed before it is proposed. The objects that it would store may set only
//     allowed fields (write.go, fields.go, spec.go). This covers every handler that passes its
//     context to the store, and dry runs too.
//  4. Responses and errors lose what the caller may not see (filter.go, text.go).
//
// A method or spec field without a rule is refused. An object that the caller may not see is
// reported exactly like one that does not exist.
package guard
