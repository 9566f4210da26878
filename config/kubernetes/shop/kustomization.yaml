# The app of the examples. Only the targetPort of its Service has to do with ringside.
resources: [shop.yaml]
