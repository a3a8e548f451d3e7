// Package imagechoice decides which image each service of a deploy gets. It is pure: [Facts] go in, and the first row
// of the table in table.go that matches gives a service its image, with the reason.
//
// swarmctl runs it, because it must also work with older leaders.
package imagechoice
