package verdict

// Concurrency is the number of sites that a node requests at a time.
const Concurrency = 32
