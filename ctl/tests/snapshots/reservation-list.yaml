reservations:
- space: default
  first: "10.20.0.11"
  last: "10.20.0.11"
  identity: shop/db-0
  note: null
  revision:
    index: 9
    position: 0
- space: default
  first: "10.20.0.200"
  last: "10.20.0.215"
  identity: null
  note: printers
  revision: null
version: 1
