// Package images has no code. Its subpackages decide which image a service runs, and get that image to the nodes.
// Automatic updates are deploys, and so are in stack/autoupdate. The pruning of images is in machine/diskspace.
//
//   - imagechoice decides which image each service of a deploy gets.
//   - shipped takes the images that swarmctl builds to the engines, without a registry.
//   - registry asks registries, and logins stores the logins to them.
//   - imageconfig reads what an image declares, and thirdparty says which images are other people's.
//   - keepertags tags images on a node, so that its engine keeps them.
package images
