# ringside as a native sidecar in a Deployment. The image of the app does not change.
resources: [../shop]
components: [../component]
configMapGenerator:
  - name: shop-ringside
    files: [ringside.yaml]
    options: {disableNameSuffixHash: true} # the name stays, so a change reaches the running pods
