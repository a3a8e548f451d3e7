// Package imagechoice decides which image each service of a deploy gets. Under 'up', a service keeps its image until
// the user asks for another, because a newer image may convert its data, and an older one may then damage that.
//
// The package is pure: [Facts] go in, and the first row of the table in table.go that matches gives a service its image,
// with the reason. swarmctl runs the table, and asks the registries for its facts. The leader then calls [Accept],
// because another deploy may have changed an image while this one was building. It calls [CheckStart] before it
// starts a stopped service.
//
// The plan of a deploy adjusts the choice in one case: it adds the digest to a tag that runs without one, if the tasks of
// that service are replaced anyway.
//
// For the services that are built, the table in builds.go decides from [BuildFacts] whether a project that moves from
// Compose keeps the images that Compose has built.
package imagechoice
