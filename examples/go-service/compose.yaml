# The service in containers. images.sh makes its image.

x-node: &node
  image: ${IMAGE:-go-service:1}
  environment:
    DEFECT: ${DEFECT:-}
  stop_grace_period: 5s

services:
  n1:
    <<: *node
    command: go-service --listen=n1:7000 --leader=n1:7000 --members=n1:7000,n2:7000,n3:7000 --data=/data
    volumes: [data1:/data]
  n2:
    <<: *node
    command: go-service --listen=n2:7000 --leader=n1:7000 --members=n1:7000,n2:7000,n3:7000 --data=/data
    volumes: [data2:/data]
  n3:
    <<: *node
    command: go-service --listen=n3:7000 --leader=n1:7000 --members=n1:7000,n2:7000,n3:7000 --data=/data
    volumes: [data3:/data]

volumes:
  data1:
  data2:
  data3:
