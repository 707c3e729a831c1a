# An application and its database. Make the image first:
#
#   ../../compose/image.sh receipts:1 redis-server redis-cli sh grep head sleep

services:
  redis:
    image: ${IMAGE:-receipts:1}
    command: redis-server --protected-mode no --appendonly yes --appendfsync always --dir /data
    volumes: [data:/data]
  worker:
    image: ${IMAGE:-receipts:1}
    command: sh /worker.sh
    environment:
      REDIS_URL: redis://redis:6379
      TAKE: ${TAKE:-LPOP jobs}
    volumes: [./worker.sh:/worker.sh:ro]
    depends_on: [redis]

volumes:
  data:
