// Package browser tests the dashboard in headless Chromium against three swarmd processes on loopback.
// What only a Docker Engine provides is tested on a prepared state.
//
// `make test-browser` runs it. It needs chromium on PATH, or its path in CHROMIUM. SCREENSHOTS names
// a directory for pictures of each page in light, dark and phone form.
package browser
