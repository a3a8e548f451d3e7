// Package autoupdate finds the images that a stack has rejected, which its automatic updates skip.
package autoupdate
