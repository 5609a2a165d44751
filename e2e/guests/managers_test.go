package guests

var networkManagers = []published{}
