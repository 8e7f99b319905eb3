@node "%~dp0mqbroker" %*
