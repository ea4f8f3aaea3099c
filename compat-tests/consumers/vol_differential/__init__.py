"""A seeded differential test: the same calls of h5py on a native file and on a file of the DAOS connector."""
