"""The code that tests share. No test imports another one."""
