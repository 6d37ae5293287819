about: The words for selectors that are wrong
steps:
- GET secrets?labelSelector=a in b:
- GET secrets?labelSelector==b:
- GET secrets?labelSelector=a,:
- GET secrets?labelSelector=a>b:
- GET secrets?fieldSelector=a:
- GET secrets?fieldSelector=type!:
