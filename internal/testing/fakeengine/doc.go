// Package fakeengine stands in for Docker Engines that tests cannot run. It answers /_ping and
// /version and enforces a range of API versions, as dockerd does. The test answers everything else.
package fakeengine
