// Package accesscmd has the commands context, user, whoami, audit and registry.
package accesscmd
