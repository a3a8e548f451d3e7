package problem

// NoAddress starts the reason that a swarmd gives for an [AddressMismatch] if its machine has booted without an address.
const NoAddress = "the machine has started without its address"
