// Package outdated compares the images of services with their registries, for "swarmctl image outdated" and automatic updates.
//
// # Guarantees
//
//   - It stores nothing, and asks a registry only on behalf of a caller. It downloads an index only if a tag has moved.
//   - A lookup that fails or hangs changes no result of another registry, and is reported with its service.
//   - A caller learns only of the services that it may see, and a deploy user only with the logins that it may pull with.
package outdated
