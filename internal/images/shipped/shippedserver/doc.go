// Package shippedserver implements skep.v1.Images and skep.v1.ImageLayers on a manager.
//
// An image is a record in the store, and its layers are files on every manager. Guarantees:
//   - A record is written only after a majority of the voters has its layers on disk. The others catch up.
//   - A spec can name an image only while its record exists, and the transaction that deletes a record checks
//     that nothing uses it.
//   - A manager deletes a file only if a linearizable read shows no record of it, and no upload or commit has
//     asked for it within layers.Grace.
//   - The deploy role can use only the layers that its stack has uploaded.
package shippedserver
