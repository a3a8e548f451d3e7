// Package statemetrics exports Prometheus metrics about services and address usage.
//
// The figures come from status.Service and allocator.Usage, which read every task. Run
// therefore computes them in the background, and a scrape only copies the latest result. Nothing is
// exported unless Run is running.
package statemetrics
