# Not part of the payload: a standby that has fetched the repository can take over while git is down.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: apps
spec:
  interval: 1m
  url: https://git.example.com/apps
  ref: {branch: main}
