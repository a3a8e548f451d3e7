// Package secrets fetches the values of driver-backed secrets from plugins.
//
// It implements Docker's secret provider protocol: a JSON POST to
// /SecretProvider.GetSecret returns Value (base64), DoNotReuse and Err. The leader
// makes the call, so every manager needs the plugin.
//
// Plugins is safe for concurrent use and caches nothing. Errors never quote a
// malformed response, which may contain the secret.
package secrets
