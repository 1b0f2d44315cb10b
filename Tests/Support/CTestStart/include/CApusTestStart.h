// The module has only a constructor, and nothing to call.
