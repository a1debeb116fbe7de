version: 1
table: carts
ttl: 30d
