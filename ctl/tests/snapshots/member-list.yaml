members:
- id: 12
  idText: "12"
  name: quorate-0
  address: quorate-0.example.org:7600
  role: voter
  leader: true
  answers: true
  matched: 4211
  behind: 0
- id: 71
  idText: "71"
  name: quorate-1
  address: quorate-1.example.org:7600
  role: voter
  leader: false
  answers: false
  matched: 4000
  behind: 211
- id: 85
  idText: "85"
  name: quorate-1
  address: quorate-1.example.org:7600
  role: learner
  leader: false
  answers: true
  matched: 3900
  behind: 311
- id: 33
  idText: "33"
  name: quorate-2
  address: quorate-2.example.org:7600
  role: voter
  leader: false
  answers: true
  matched: 4211
  behind: 0
applicants:
- id: 99
  idText: "99"
  name: quorate-3
  address: quorate-3.example.org:7600
changing: true
