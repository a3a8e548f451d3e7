// Package monitorcmd has the commands events, stats, notify and ui.
package monitorcmd
