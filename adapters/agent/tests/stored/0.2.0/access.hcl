access {
  token "operator" {
    hash     = "v1:44b8e48c1a4754051bc4139e4077d6861e82a63d60f39ebc7dd1cbd51b7919b8"
    policies = ["global-management"]
  }
}
