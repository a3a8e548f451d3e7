// Package plugintest provides a CSI driver for tests. It records calls and supports
// fault injection.
package plugintest
