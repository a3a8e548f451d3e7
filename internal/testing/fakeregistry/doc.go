// Package fakeregistry is an image registry on the loopback interface that counts pulls.
package fakeregistry
