# The ApplicationSet adds name, address and rank.
callsign: federation
# Set this to "" once all members have joined, so that a rebuilt cluster does not bootstrap a second fleet.
founder: newyork
fleet: [172.18.100.100, 172.18.100.200]
image: nginx:1.28
replicas: 2
