// Package https embeds the example proxy for 'swarmctl proxy init'.
package https

import _ "embed" // for go:embed

//go:embed proxy/compose.yaml
var proxy string

// Proxy returns the Compose file of the proxy.
func Proxy() string { return proxy }
