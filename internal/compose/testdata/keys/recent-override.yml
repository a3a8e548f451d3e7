# The docker CLI 20.10 appends volumes. Later versions merge them by target and sort them.
services:
  job:
    volumes: ["./site:/data", "data:/a"]
