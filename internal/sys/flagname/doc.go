// Package flagname gives command-line flags alternative names, and suggests a flag when the user
// mistypes one.
package flagname
