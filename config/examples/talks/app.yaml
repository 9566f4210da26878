routes:
  - {match: "/talks/{id}", key: "talk:{id}"}
