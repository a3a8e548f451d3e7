# Redis, with its snapshots in a volume.
packages redis-server
mkdir data
instructions 'EXPOSE 6379' 'VOLUME /data' 'WORKDIR /data' 'CMD ["redis-server", "--protected-mode", "no"]'
